# Kafka's formats.
ox_module(NAME wire/kafka LEVEL 1 USES base wire FOLDERS .)
file(GLOB_RECURSE inputs RELATIVE ${CMAKE_SOURCE_DIR} CONFIGURE_DEPENDS
    ${CMAKE_SOURCE_DIR}/spec/kafka/*.json ${CMAKE_SOURCE_DIR}/spec/kafka/*.txt ${CMAKE_SOURCE_DIR}/tools/kafkagen/*.py)
ox_generate(ox_wire_kafka SCRIPT tools/kafkagen INPUT spec/kafka OUTPUTS kafka_messages.h kafka_messages.c
    DEPENDS ${inputs})
ox_fuzz(NAME kafka_messages SOURCE codec_fuzz.c USES wire/kafka)
