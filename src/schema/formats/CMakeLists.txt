ox_module(NAME schema/formats LEVEL 2
    USES base schema/compat
    FOLDERS core .
    PACKAGES jansson)
