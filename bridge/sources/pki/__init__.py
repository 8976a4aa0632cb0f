"""Certificates of a role of the PKI engine, each with a private key of its own."""
