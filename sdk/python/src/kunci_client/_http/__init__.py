"""Lists and watches, which use the HTTP API of the client's nodes.

`reads` has the calls, `nodes` finds a node that answers one, and `feed` runs it on a thread of its
own, because the standard library's HTTP client blocks.
"""
