ox_module(NAME client/options LEVEL 2 USES base io io/tls client FOLDERS .)
