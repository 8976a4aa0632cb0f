# Reads lists of rights, and last the server's databases. Prints each database in which one of the rights
# applies, and adds its target in a GRANT.
FILENAME != "databases" {
  if (is_privilege($2) && !is_administrative($2, $3)) targets[$3] = 1
  next
}
{
  is_home = $2 == database
  for (target in targets) if (reaches(target, $2)) is_home = 1
  if (is_home && $2 != "information_schema") print $1, $2, all_of($2)
}
