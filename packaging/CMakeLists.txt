# What `make install` and `make deb` take along. Where things go is decided when they are installed: install.cmake.
install(TARGETS oxbowd oxbowctl oxbow-bench oxbow-inspect RUNTIME DESTINATION bin)
install(TARGETS ox_plugin_protobuf LIBRARY DESTINATION lib/oxbow)
install(CODE "set(source \"${CMAKE_SOURCE_DIR}\")\nset(build \"${CMAKE_BINARY_DIR}\")")
install(SCRIPT install.cmake)

set(CMAKE_SKIP_INSTALL_ALL_DEPENDENCY ON PARENT_SCOPE) # packing builds nothing: `make deb` has
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_DIRECTORY ${CMAKE_BINARY_DIR})
set(CPACK_PACKAGE_NAME oxbow)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_DEBIAN_DEBUGINFO_PACKAGE ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
# Mirrors and logins verify servers with the system's authorities. dpkg-shlibdeps misses the libraries that are loaded on
# first use.
set(CPACK_DEBIAN_PACKAGE_DEPENDS "adduser, ca-certificates, libgssapi-krb5-2, libpq5 (>= 14)")
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_MAINTAINER "Oxbow maintainers <maintainers@oxbow.example>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "streaming broker for Apache Kafka and Apache Pulsar clients")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION
"Kafka and Pulsar clients connect to it unmodified. Messages are acknowledged
when they are on stable storage: a local disk, a bucket or Apache BookKeeper.
A stream can move to other storage or another broker while its clients work.

This package has the broker oxbowd with its systemd units, the command line
tool oxbowctl, the load generator oxbow-bench and oxbow-inspect, which looks
into a stopped broker's data.")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(deb ${CMAKE_CURRENT_SOURCE_DIR}/deb)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${deb}/conffiles ${deb}/postinst ${deb}/prerm ${deb}/postrm)
include(CPack)
