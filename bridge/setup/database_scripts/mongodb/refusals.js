// Each line is a reason to change nothing.
if (stored?.inPlaceOf && stored.inPlaceOf !== "@user@") {
  say("refusals", `The role @name@ has the rights of ${stored.inPlaceOf}. Give @user@ a role of its own: print the script with another --name.`);
} else if (!present && !stored && !group) {
  say("refusals", "The user @user@ exists neither in @database@ nor in admin: correct --user, or restore that user with its roles.");
} else if (!group) {
  for (const role of wanted.definition.roles) {
    if (!describe(role)) say("refusals", `Vault's users need the role ${role.role} of @database@, which is gone: restore it first.`);
  }
}
