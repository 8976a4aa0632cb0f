"""The scripts of ``database setup`` and ``database leave``, on real servers."""
