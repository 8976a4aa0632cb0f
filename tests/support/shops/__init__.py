"""One application's database on each kind of server, as ``database setup`` finds it."""
