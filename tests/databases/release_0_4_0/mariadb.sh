# The commands of the manual of release 0.4.0, whose results the scripts must adopt.
mariadb <<SQL
CREATE USER vault@'%' IDENTIFIED BY '$admin';
GRANT CREATE USER, CONNECTION ADMIN ON *.* TO vault@'%';
GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO vault@'%' WITH GRANT OPTION;
SQL
vault secrets enable -path=mariadb database
vault write mariadb/config/shop plugin_name=mysql-database-plugin allowed_roles=shop \
  username=vault password="$admin" connection_url='{{username}}:{{password}}@tcp(db:3306)/'
vault write mariadb/roles/shop db_name=shop default_ttl=168h max_ttl=720h \
  creation_statements="CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';
    GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO '{{name}}'@'%'" \
  revocation_statements="DROP USER IF EXISTS '{{name}}'@'%'; KILL USER '{{name}}'"
