BEGIN {
  FS = OFS = "\t"
  database = "@database@"
  split(ENVIRON["database_rights"], database_rights, ",")
  for (i in database_rights) is_database_right[database_rights[i]] = 1
  whole_database = all_of(database)
}

function is_privilege(right) { return right !~ /^(LOGIN|PLUGIN|ROLE|DEFAULT ROLE|NOT .*)$/ }
function is_on_database(target) { return target ~ /`[.][*]$/ }
function without_column(right) { sub(/ [(].*/, "", right); return right }
function schema_of(target,  parts) { split(target, parts, "`"); return parts[2] }
function unescaped(text) { gsub(/\\/, "", text); return text }

# In a GRANT on a database, `_` and `%` are wildcards, unless they are escaped or partial_revokes is on.
function all_of(schema,  escaped) {
  while (ENVIRON["has_wildcards"] && match(schema, /[_%]/)) {
    escaped = escaped substr(schema, 1, RSTART - 1) "\\" substr(schema, RSTART, 1)
    schema = substr(schema, RSTART + 1)
  }
  return "`" escaped schema "`.*"
}

function is_like(text, pattern,  first) {
  if (pattern == "") return text == ""
  first = substr(pattern, 1, 1)
  if (first == "%") return is_like(text, substr(pattern, 2)) || (text != "" && is_like(substr(text, 2), pattern))
  if (first == "\\") pattern = substr(pattern, 2)
  if (text == "" || (first != "_" && substr(pattern, 1, 1) != substr(text, 1, 1))) return 0
  return is_like(substr(text, 2), substr(pattern, 2))
}

function reaches(target, schema) {
  if (is_on_database(target) && ENVIRON["has_wildcards"]) return is_like(schema, schema_of(target))
  return schema_of(target) == schema
}

function is_administrative(right, target) {
  if (!is_privilege(right)) return 0
  if (right == "SELECT" && target ~ /^`mysql`[.]`time_zone/) return 0
  return target == "*.*" || right == "PROXY" || reaches(target, "mysql") || reaches(target, "sys") ||
    reaches(target, "performance_schema")
}
