"""The rollout of each service: its status, and the verdict, rollback and admission rules."""
