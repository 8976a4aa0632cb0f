-- A member inherits neither settings nor a connection limit, so they are copied.
DO $settings$ DECLARE
  source pg_roles := (SELECT r FROM pg_roles AS r WHERE rolname = '{{group}}');
  own text[] := ARRAY(SELECT split_part(unnest(rolconfig), '=', 1) FROM pg_roles WHERE rolname = '{{name}}');
  key text;
  value text;
BEGIN
  FOR key, value IN SELECT split_part(setting, '=', 1), substr(setting, strpos(setting, '=') + 1)
    FROM pg_db_role_setting LEFT JOIN pg_database ON pg_database.oid = setdatabase, unnest(setconfig) AS setting
    WHERE setrole = source.oid AND (setdatabase = 0 OR datname = current_database()) ORDER BY setdatabase
  LOOP
    CONTINUE WHEN key = ANY (own) AND key <> 'role';
    IF key ~ '^(search_path|temp_tablespaces|\w+_preload_libraries)$' THEN
      -- Each item of a list is quoted by itself.
      SELECT coalesce(string_agg(quote_literal(CASE
        WHEN item = '$user' AND to_regnamespace(quote_ident(source.rolname)) IS NOT NULL THEN source.rolname::text
        ELSE item END), ', '), quote_literal('')) INTO value
      FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^", ]+)', 'g') AS part,
        coalesce(replace(part[1], '""', '"'), part[2]) AS item;
    ELSE
      value := quote_literal(value);
    END IF;
    BEGIN
      EXECUTE format('ALTER ROLE %I SET %I = %s', '{{name}}', key, value);
    -- The proof lists a setting that only a superuser may make.
    EXCEPTION WHEN insufficient_privilege THEN NULL;
    END;
  END LOOP;
  IF source.rolconnlimit > 0 AND (SELECT rolconnlimit < 0 FROM pg_roles WHERE rolname = '{{name}}') THEN
    EXECUTE format('ALTER ROLE %I CONNECTION LIMIT %s', '{{name}}', source.rolconnlimit);
  END IF;
END $settings$;
