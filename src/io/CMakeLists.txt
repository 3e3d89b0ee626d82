ox_module(NAME io LEVEL 1 USES base FOLDERS . disk net)
