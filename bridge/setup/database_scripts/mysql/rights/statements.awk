# Prints the statements that give these rights to the user {{name}}.
function account(host) { return "'{{name}}'@'" host "'" }
function if_present(opening, host) {
  return "CALL `@tools@`.if_present('" opening " TO `{{name}}`@`" host "`');"
}

$2 == "PLUGIN" { plugin[$1] = "WITH " $3 " "; next }
$2 == "LOGIN" { hosts[++host_count] = $1; options[$1] = $3; next }
$2 == "DEFAULT ROLE" { default_roles[$1] = default_roles[$1] "," $3; next }
$2 == "ROLE" { singles[++single_count] = if_present("GRANT " $3, $1); next }
$2 ~ /[(]/ { singles[++single_count] = if_present("GRANT " $2 " ON " $3, $1); next }
{
  key = $1 FS $3
  if (!(key in rights)) keys[++key_count] = key
  rights[key] = rights[key] ", " $2
}

END {
  for (i = 1; i <= host_count; i++) {
    host = hosts[i]
    print "CREATE USER " account(host) " IDENTIFIED " plugin[host] "BY '{{password}}'" options[host] " PASSWORD EXPIRE NEVER;"
  }
  for (i = 1; i <= key_count; i++) {
    split(keys[i], parts, FS)
    grant = "GRANT " substr(rights[keys[i]], 3) " ON " parts[2]
    print (is_on_database(parts[2]) ? grant " TO " account(parts[1]) ";" : if_present(grant, parts[1]))
  }
  for (i = 1; i <= single_count; i++) print singles[i]
  for (host in default_roles) print if_present("SET DEFAULT ROLE " substr(default_roles[host], 2), host)
}
