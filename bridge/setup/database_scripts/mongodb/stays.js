// Lists what Vault's users do not get, as "what => remedy".
for (const role of present?.roles ?? []) {
  if (isPassedWhole(role)) continue;
  say("stays", `any right to manage users or the server, or to use another database, that the role ${role.role} on ${role.db} includes` +
    " => do such work as an administrator; for another database, first grant @user@ a role of that database");
}
if (present?.db === "admin") {
  say("stays", "authSource=admin => Vault's users are in @database@: remove that option from the application");
}

// The dry run has no user of Vault's to ask, so it adds up what one would get.
const isGroupKept = group && !isGroupUnused;
let future = (isGroupKept ? group.inheritedPrivileges : wanted.definition?.privileges) ?? [];
for (const role of [...(isGroupKept ? [] : wanted.definition?.roles ?? []), ...wanted.elsewhere]) {
  const details = describe(role);
  if (details) future = future.concat(details.inheritedPrivileges);
}
for (const line of deniedTo({inheritedPrivileges: future})) say("stays", line);
