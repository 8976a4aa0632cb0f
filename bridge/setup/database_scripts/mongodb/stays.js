// Lists what Vault's users do not get, as "what => remedy".
const group = app.getRole("@owner@");
const granted = ["read", "readWrite", "dbAdmin", "@owner@"].map(role => ({role, db: "@database@"}));
if (group) granted.push(...group.inheritedRoles);

for (const source of [app, admin]) {
  const user = source.getUser("@user@", {showAuthenticationRestrictions: true});
  if (!user) continue;
  for (const role of user.roles) {
    if (granted.some(each => each.role === role.role && each.db === role.db)) continue;
    let remedy = `db.getSiblingDB("@database@").grantRolesToRole("@owner@", [${JSON.stringify(role)}])`;
    if (role.db !== "@database@") {
      remedy = `add it to the creation_statements, and give @admin@ grantRole on ${role.db}`;
    }
    print(`the role ${role.role} on ${role.db} => if the application needs it: ${remedy}`);
  }
  if (user.authenticationRestrictions?.length) {
    print("the authenticationRestrictions of @user@ => set them on @owner@, with updateRole");
  }
  if (user.db === "admin") {
    print("authSource=admin => Vault's users are in @database@: remove that option from the application");
  }
}
