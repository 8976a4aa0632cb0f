-- For kill_sessions. KILL USER would also end other users' sessions that run a routine of this definer.
GRANT CONNECTION ADMIN ON *.* TO '@admin@'@'%';
