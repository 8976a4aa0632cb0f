-- A migration's views and triggers run as the user that made them, and fail once it is dropped.
-- So the user is locked, and dropped only when it defines nothing.
CALL `@tools@`.on_each_host('ALTER USER IF EXISTS', '{{name}}', 'ACCOUNT LOCK');
CALL `@tools@`.kill_sessions('{{name}}');
CALL `@tools@`.retire('{{name}}');
