@rem Runs robust-server from this clone on Windows, after `npm start` has built it.
@node "%~dp0..\apps\robust-server\dist\robust-server.launcher.mjs" %*
