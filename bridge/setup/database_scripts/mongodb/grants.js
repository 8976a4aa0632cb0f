// Vault's users get their rights through one role. One that is in use stays as it is.
if (!group) {
  app.createRole({role: "@owner@", ...wanted.definition});
} else if (!stored && present && !app.getUsers({filter: {"roles.role": "@owner@"}}).users.length) {
  app.updateRole("@owner@", wanted.definition);
}
for (const role of wanted.elsewhere) {
  admin.grantPrivilegesToRole("@admin@", [{resource: {db: role.db, collection: ""}, actions: ["grantRole"]}]);
}
