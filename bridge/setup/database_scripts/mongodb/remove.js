// The role @owner@ stays, for the static user.
if (admin.getUser("@admin@")) admin.dropUser("@admin@");
if (admin.getRole("@admin@")) admin.dropRole("@admin@");
