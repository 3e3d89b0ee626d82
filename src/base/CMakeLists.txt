ox_module(NAME base LEVEL 0
    FOLDERS . log encoding sets stats
    PACKAGES zlib uthash xxhash jansson)
