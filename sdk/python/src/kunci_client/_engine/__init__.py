"""The engine behind both interfaces: connections, repeated requests and renewals.

All of it runs on the library's thread, unless its documentation says "any thread". So it needs no
locks, and neither a `KeyboardInterrupt` nor a caller's cancellation can stop it halfway.

The layers, from the top: `engine` runs the `job`s of one client; `acquire`, `release`, `transfer`,
`sessions` and `keeper` do the work; `decide` repeats a request; `tries` follows redirects and
collects late answers; `links`, `link`, `connection` and `dial` carry the lines; `reactor` is the
thread.
"""
