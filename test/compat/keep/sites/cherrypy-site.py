# cherrypy-site.py HTTP_PORT PORT: CherryPy's sessions, beside a cache whose keys are digests.
import hashlib
import sys

import cherrypy
from cherrypy.lib.sessions import MemcachedSession

http_port, port = sys.argv[1:3]


class Site:
    @cherrypy.expose
    def login(self, **query):
        [user] = query
        cherrypy.session["user"] = user
        MemcachedSession.cache.set(hashlib.md5(user.encode()).hexdigest(), "page", 3600)

    @cherrypy.expose
    def user(self):
        return cherrypy.session.get("user", "")


cherrypy.config.update({
    "environment": "production",
    "server.socket_port": int(http_port),
    "tools.sessions.on": True,
    "tools.sessions.storage_class": MemcachedSession,
    "tools.sessions.servers": [f"127.0.0.1:{port}"],
})
cherrypy.quickstart(Site())
