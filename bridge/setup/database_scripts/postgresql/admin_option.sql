-- Lets Vault renew and revoke the user after an upgrade. PostgreSQL 16 and later grant this themselves.
DO $$ BEGIN
  IF current_setting('server_version_num')::int < 160000 THEN
    GRANT "{{name}}" TO "@admin@" WITH ADMIN OPTION;
  END IF;
END $$;
