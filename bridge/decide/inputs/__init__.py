"""Complete the inputs of a decision: the list of secrets, and the state of Vault.

These rules expand trees and service labels into secrets, choose further paths to read, and infer
Vault's state for commands that have no login.
"""
