"""A pylibmc client that repeats `get` and `set` once.

pylibmc reports a closed connection as an error instead of reconnecting. Copy this file into your
application, and import `Client` from here instead of from pylibmc.
"""
import pylibmc


def repeated(method):
    def call(self, *args, **options):
        try:
            return method(self, *args, **options)
        except pylibmc.Error:
            self.disconnect_all()
            return method(self, *args, **options)
    return call


class Client(pylibmc.Client):
    get = repeated(pylibmc.Client.get)
    set = repeated(pylibmc.Client.set)
