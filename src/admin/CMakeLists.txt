ox_module(NAME admin LEVEL 8
    USES base io io/tls wire metastore client/http auth ledger mledger schema broker move/storage move/ownership move/ownership/balance
        move/mirror kafka
    FOLDERS http rest cluster namespace topic kafka mirror stats .
    TEST_USES io/posix sim/place
    PACKAGES jansson)

ox_fuzz(NAME http SOURCE http/http_fuzz.c USES admin)

file(GLOB routes RELATIVE ${CMAKE_SOURCE_DIR} CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/spec/rest/*.json)
ox_generate(ox_admin SCRIPT tools/restgen.py INPUT spec/rest OUTPUTS rest_routes.h DEPENDS ${routes} tools/tablegen.py)
