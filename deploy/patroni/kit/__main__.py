"""Patroni starts the server from a new Python process, which would run any other main module again."""
import member

member.main()
