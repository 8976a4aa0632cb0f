-- MySQL has no KILL USER, so kill_sessions ends each session.
GRANT CONNECTION_ADMIN ON *.* TO '@admin@'@'%';
