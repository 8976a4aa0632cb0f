-- The roles of the present user stay behind.
SELECT CONCAT('the role ', FROM_USER, ' => if the application needs it outside @database@, add it to the creation_statements')
FROM mysql.role_edges WHERE TO_USER = '@user@';
