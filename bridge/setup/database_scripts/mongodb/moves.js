if (group && (stored || !present)) {
  say("moves", "the role @owner@ of Vault's users exists, and keeps its rights");
} else if (wanted.definition) {
  const {roles, privileges, authenticationRestrictions} = wanted.definition;
  const rights = [...roles.map(role => role.role),
    ...privileges.map(({resource, actions}) => `${actions.join(", ")} on ${resource.collection || "each collection"}`)];
  say("moves", `Vault's users get these rights on @database@, through the role @owner@: ${rights.join("; ") || "none"}`);
  if (authenticationRestrictions?.length) say("moves", "they may log in only from where @user@ may");
}
for (const role of wanted.elsewhere) {
  say("moves", `Vault's users get ${role.role} on ${role.db}; for that, @admin@ may grant any role of ${role.db}`);
}
