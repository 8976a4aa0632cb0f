// Vault's own account manages the users of this one database, and rotates its own password.
if (!admin.getRole("@admin@")) {
  admin.createRole({role: "@admin@", privileges: [], roles: []});
}
admin.grantPrivilegesToRole("@admin@", [
  {resource: {db: "@database@", collection: ""}, actions: ["createUser", "dropUser", "grantRole"]},
  {resource: {db: "admin", collection: ""}, actions: ["changeOwnPassword"]},
]);
if (!admin.getUser("@admin@")) {
  admin.createUser({user: "@admin@", pwd: password, roles: []});
}
admin.grantRolesToUser("@admin@", ["@admin@"]);
