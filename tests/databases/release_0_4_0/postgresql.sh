# The commands of the manual of release 0.4.0, whose results the scripts must adopt.
old_user=postgres   # the tables' owner, as `\dt` shows it; for a new database, your own user
cat > owner.sql <<'SQL'
\set ON_ERROR_STOP on
SELECT oid AS old, rolsuper AS super FROM pg_roles WHERE rolname = :'old_user' \gset
SELECT 'CREATE DATABASE shop' WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'shop') \gexec
\connect shop
SELECT 'CREATE ROLE shop_owner' WHERE to_regrole('shop_owner') IS NULL \gexec
SELECT format('GRANT %I TO CURRENT_USER', :'old_user') WHERE NOT pg_has_role(:old, 'USAGE') \gexec
GRANT shop_owner TO CURRENT_USER, :"old_user";
GRANT ALL ON DATABASE shop TO shop_owner;
SELECT format('GRANT ALL ON SCHEMA %I TO shop_owner', nspname) FROM pg_namespace
WHERE nspname !~ '^(pg_|information_schema$)' AND has_schema_privilege(:old, oid, 'CREATE') \gexec

SET lock_timeout = '1s';
SELECT format('ALTER %s %s OWNER TO shop_owner', replace(type, 'statistics object', 'statistics'), identity)
FROM (SELECT tableoid, oid, datdba FROM pg_database WHERE datname = current_database()
  UNION SELECT tableoid, oid, nspowner FROM pg_namespace
  UNION SELECT tableoid, oid, relowner FROM pg_class WHERE relkind NOT IN ('i', 'I')
  UNION SELECT tableoid, oid, typowner FROM pg_type
  UNION SELECT tableoid, oid, proowner FROM pg_proc WHERE NOT (prosecdef AND :'super')
  UNION SELECT tableoid, oid, stxowner FROM pg_statistic_ext
  UNION SELECT tableoid, oid, collowner FROM pg_collation
  UNION SELECT 'pg_largeobject'::regclass, oid, lomowner FROM pg_largeobject_metadata
) AS objects (class, id, owner), pg_identify_object(class, id, 0)
WHERE owner = :old AND pg_has_role(:old, 'shop_owner', 'USAGE')
  AND coalesce(schema, identity) !~ '^(pg_|information_schema$)'
  AND (class, id) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i') AND objsubid = 0)
ORDER BY type = 'sequence' \gexec

SELECT schemaname, tablename AS not_moved, tableowner FROM pg_tables
WHERE tableowner <> 'shop_owner' AND schemaname !~ '^(pg_|information_schema$)';
SQL
psql --quiet --set old_user="$old_user" --file owner.sql postgres
admin=$(head -c 18 /dev/urandom | base64 | tr +/ -_)
psql --quiet --set ON_ERROR_STOP=1 shop <<SQL
CREATE ROLE shop_vault_admin LOGIN CREATEROLE PASSWORD '$admin';
GRANT shop_owner TO shop_vault_admin WITH ADMIN OPTION;
SQL
vault secrets list | grep -q ^database/ || vault secrets enable database
vault write database/config/shop plugin_name=postgresql-database-plugin allowed_roles=shop \
  username=shop_vault_admin password="$admin" \
  connection_url="postgresql://{{username}}:{{password}}@$PGHOST:${PGPORT:-5432}/shop?sslmode=${PGSSLMODE:-verify-full}"
vault write -f database/rotate-root/shop     # from now on only Vault knows the admin's password

cat > creation.sql <<'SQL'
CREATE ROLE "{{name}}" WITH LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}' IN ROLE shop_owner;
GRANT "{{name}}" TO shop_vault_admin;
ALTER ROLE "{{name}}" SET ROLE shop_owner;
SQL
cat > revocation.sql <<'SQL'
DO $$ BEGIN
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = '{{name}}') THEN
    ALTER ROLE "{{name}}" NOLOGIN;
    PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}';
    REASSIGN OWNED BY "{{name}}" TO shop_owner;
    DROP OWNED BY "{{name}}";
    DROP ROLE "{{name}}";
  END IF;
END $$;
SQL
vault write database/roles/shop db_name=shop default_ttl=168h max_ttl=720h \
  creation_statements=@creation.sql revocation_statements=@revocation.sql
