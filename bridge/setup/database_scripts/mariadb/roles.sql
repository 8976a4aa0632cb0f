-- The roles of the present user stay behind. MariaDB shares most other statements with MySQL.
SELECT CONCAT('the role ', Role, ' => if the application needs it outside @database@, add it to the creation_statements')
FROM mysql.roles_mapping WHERE User = '@user@';
