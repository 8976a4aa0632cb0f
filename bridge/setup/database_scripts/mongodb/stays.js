// Lists what Vault's users do not get, as "what => remedy".
for (const role of present?.roles ?? []) {
  if (isPassedWhole(role)) continue;
  say("stays", `any right to manage users or the server, or to use another database, that the role ${role.role} on ${role.db} includes` +
    " => do such work as an administrator; for another database, first grant @user@ a role of that database");
}
if (present?.db === "admin") {
  say("stays", "authSource=admin => Vault's users are in @database@: remove that option from the application");
}
