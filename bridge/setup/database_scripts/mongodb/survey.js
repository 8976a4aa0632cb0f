// Derives the rights of Vault's users from the present user. It only reads.
const inFull = {showPrivileges: true, showAuthenticationRestrictions: true};
const present = app.getUser("@user@", inFull) ?? admin.getUser("@user@", inFull);
const group = app.getRole("@owner@", inFull);
const isAdopted = stored && !stored.inPlaceOf && present;  // a role of release 0.5.0
const isGroupUnused = !stored && present && !app.getUsers({filter: {"roles.role": "@owner@"}}).users.length;
const json = JSON.stringify;
const here = role => ({role, db: "@database@"});
const describe = role => db.getSiblingDB(role.db).getRole(role.role, inFull);

// With these actions, a credential could create a login that outlives its revocation.
const managesUsers = action =>
  /^((create|drop|view)(User|Role)|(grant|revoke)Role|change(Password|CustomData)|setAuthenticationRestriction|anyAction)$/.test(action);
const isPassedWhole = role => !["admin", "config", "local"].includes(role.db) &&
  !describe(role).inheritedPrivileges.some(privilege => privilege.actions.some(managesUsers));

// The share of one database in the built-in roles that are not passed on whole.
const shares = {
  dbOwner: ["readWrite", "dbAdmin"], root: ["readWrite", "dbAdmin"],
  readAnyDatabase: ["read"], readWriteAnyDatabase: ["readWrite"], dbAdminAnyDatabase: ["dbAdmin"],
};

function derive() {
  const roles = [], privileges = [];
  let restrictions = present.authenticationRestrictions ?? [];
  const pending = [...present.roles];
  for (const role of pending) {
    if (isPassedWhole(role)) {
      if (role.role !== "@owner@") roles.push(role);
      continue;
    }
    const details = describe(role);
    if (details.isBuiltin) {
      const home = role.role === "dbOwner" ? role.db : "@database@";
      for (const share of shares[role.role] ?? []) pending.push({role: share, db: home});
      continue;
    }
    pending.push(...details.roles);
    if (!restrictions.length) restrictions = details.authenticationRestrictions ?? [];
    for (const {resource, actions} of details.privileges) {
      const passed = actions.filter(action => !managesUsers(action));
      if (!passed.length || !["", "@database@"].includes(resource.db)) continue;
      privileges.push({resource: {...resource, db: "@database@"}, actions: passed});
    }
  }
  // A role can only hold rights on its own database, so each user gets the others directly.
  const own = roles.filter(role => role.db === "@database@");
  return {
    definition: {roles: own, privileges, authenticationRestrictions: restrictions.flat()},
    elsewhere: roles.filter(role => role.db !== "@database@"),
  };
}

// An existing role in Vault decides, since the application uses it. Release 0.5.0 stored no definition.
const wanted = stored ? {
  definition: stored.definition ?? {roles: shares.dbOwner.map(here), privileges: []},
  elsewhere: stored.roles.filter(role => role.db && !["@database@", "admin"].includes(role.db)),
} : present ? derive() : {elsewhere: []};

function covers(wide, narrow) {
  if (wide.anyResource || json(wide) === json(narrow)) return true;
  if (narrow.db === undefined || !["", narrow.db].includes(wide.db)) return false;
  if ("system_buckets" in narrow) return ["", narrow.system_buckets].includes(wide.system_buckets);
  return wide.collection === narrow.collection || wide.collection === "" && !narrow.collection.startsWith("system.");
}

function rightsOnlyOf(user, other) {
  const lines = [];
  for (const {resource, actions} of user.inheritedPrivileges) {
    const shared = other.inheritedPrivileges.filter(each => covers(each.resource, resource)).flatMap(each => each.actions);
    const own = actions.filter(action => !shared.includes(action) && !shared.includes("anyAction"));
    const place = resource.db === undefined ? "the server" : `${resource.db || "*"}.${resource.collection || "*"}`;
    if (own.length) lines.push(`on ${place}: ${own.join(", ")}`);
  }
  return lines.sort();
}

const copyAnew = () => `db.getSiblingDB("@database@").updateRole("@owner@", ${json(derive().definition)})` +
  " // then run this script again. If a difference remains, it is in the creation_statements of Vault's role";

// An administrator has hundreds of server-wide actions. Their roles are listed instead.
const onData = (present?.inheritedPrivileges ?? []).filter(({resource}) =>
  ![undefined, "admin", "config", "local"].includes(resource.db) && !(resource.collection ?? "").startsWith("system."));

// Lists what the present user may read or write and another may not, as "what => remedy". A right on
// every database is an administrator's, and shows a need only for this one.
function deniedTo(other) {
  if (isAdopted) return [];  // the role may have been made for another user
  const needed = onData.map(({resource, actions}) => ({
    resource: {...resource, db: resource.db || "@database@"},
    actions: actions.filter(action => ["find", "insert", "update", "remove"].includes(action)),
  }));
  const lines = [...new Set(rightsOnlyOf({inheritedPrivileges: needed}, other))];
  if (!lines.length) return lines;
  const remedy = stored ? copyAnew() : "grant @user@ a role of that database that has these rights and manages no users";
  return [...lines.slice(0, -1), `${lines.at(-1)} => revoke from @user@ what the application does not need; for the rest: ${remedy}`];
}
