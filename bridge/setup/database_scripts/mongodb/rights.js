// Compares the privileges that the server reports for the present user and for Vault's.
const restrictionsOf = user =>
  [user.authenticationRestrictions ?? [], ...user.inheritedAuthenticationRestrictions ?? []].flat(2).map(each => json(each));

// mongosh does not cut an optional chain short.
if (!present || !present.roles.length) {
  print("unknown @user@ is gone, or has no role.");
} else {
  const dynamic = app.getUser(login, inFull);
  const remedy = (stored && !isAdopted ? "nothing, if that is meant; otherwise: " : "") + copyAnew();
  const report = (verdict, lines, advice) =>
    lines.forEach((line, index) => print(`${verdict} ${line}${advice && index === lines.length - 1 ? ` => ${advice}` : ""}`));

  const gained = rightsOnlyOf(dynamic, present);
  // The server rewrites the addresses that a user inherits. The role has them as they were written.
  const kept = [...restrictionsOf(dynamic), ...restrictionsOf(group)];
  if (restrictionsOf(present).some(each => !kept.includes(each))) {
    gained.push("logins that the authenticationRestrictions of @user@ forbid");
  }
  // Once the role is in use, updateRole on @owner@ is the way to give the application a right.
  const granted = {inheritedPrivileges: [...present.inheritedPrivileges, ...group.inheritedPrivileges]};
  const isByGroup = stored && !rightsOnlyOf(dynamic, granted).length;
  report(isAdopted || isByGroup ? "wider" : "gained", gained, remedy);

  let canBeGranted = true;
  for (const role of present.roles) canBeGranted &&= isPassedWhole(role);
  report("lost", rightsOnlyOf({inheritedPrivileges: onData}, dynamic), canBeGranted && remedy);
  report("denied", deniedTo(dynamic));
}
