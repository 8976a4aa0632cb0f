-- The static user has the rights that Vault's users had.
GRANT ALL ON `@database_pattern@`.* TO '@static@'@'%';
