ox_module(NAME base LEVEL 0
    FOLDERS . encoding sets stats
    PACKAGES zlib uthash xxhash)
