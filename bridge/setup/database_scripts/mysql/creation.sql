CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';
-- All rights on this one database, so that migrations work.
GRANT ALL ON `@database_pattern@`.* TO '{{name}}'@'%';
