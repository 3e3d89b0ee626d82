ox_module(NAME metastore/layout LEVEL 2 FOLDERS .)
ox_generate(ox_metastore_layout SCRIPT tools/treegen.py INPUT spec/trees.json OUTPUTS layout_tables.c)
