"""The scripts of ``database setup`` and ``database leave``.

A script is ``setup.sh`` or ``leave.sh`` of this folder. It includes ``common.sh``, and from the
folder of the server's kind its shell functions and its statements. ``mariadb`` holds only the files
that differ from those of ``mysql``. ``script.py`` validates every value, and puts it
in the place of words such as ``@database@``.
"""
