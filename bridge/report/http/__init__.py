"""The request and response types of the bridge's HTTP server, and its health endpoints."""
