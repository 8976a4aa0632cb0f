// The static user has the role that Vault's users had.
if (app.getUser("@static@")) {
  app.changeUserPassword("@static@", password);
} else {
  app.createUser({user: "@static@", pwd: password, roles: ["@owner@"]});
}
