@rem The scripts in package.json start with `exec`, so that signals reach them. cmd.exe runs this file instead.
@%*
