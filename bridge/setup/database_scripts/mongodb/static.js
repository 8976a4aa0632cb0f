// The static user has the roles that Vault's users had.
const roles = stored ? stored.roles.map(role => role.db ? role : role.role) : ["@owner@"];
if (app.getUser("@static@")) {
  app.changeUserPassword("@static@", password);
} else {
  app.createUser({user: "@static@", pwd: password, roles});
}
