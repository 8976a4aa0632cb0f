if (!present) {
  say("login", "@user@ does not exist");
} else if (present.inheritedRoles.some(role => role.db === "admin" && /^(root|userAdmin)/.test(role.role))) {
  say("login", "@user@ can still log in. Once no task uses it, change its password; never drop an administrator");
} else {
  say("login", `@user@ can still log in. Once no task uses it: db.getSiblingDB("${present.db}").dropUser("@user@")`);
}
