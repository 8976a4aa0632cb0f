"""Situations that several steps must recognise, such as a job or a failed release."""
