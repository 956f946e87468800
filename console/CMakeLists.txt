# cairn_console_assets: the console, built by Vite and embedded as admin::console_assets().
file(GLOB_RECURSE sources CONFIGURE_DEPENDS src/* public/*)
set(bundle "${CMAKE_CURRENT_BINARY_DIR}/dist")
set(embedded "${PROJECT_BINARY_DIR}/generated/console/assets.cc")
add_custom_command(OUTPUT ${embedded}
  COMMAND ${PROJECT_SOURCE_DIR}/scripts/npm-install console
  COMMAND node_modules/.bin/vite build --logLevel warn --emptyOutDir --outDir ${bundle}
  COMMAND ${PROJECT_SOURCE_DIR}/scripts/embed-console ${bundle} ${embedded}
  DEPENDS ${sources} index.html package-lock.json tsconfig.json vite.config.ts ${PROJECT_SOURCE_DIR}/scripts/embed-console
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} COMMENT "Building the console" VERBATIM)

add_library(cairn_console_assets STATIC ${embedded})
target_include_directories(cairn_console_assets PRIVATE "${PROJECT_SOURCE_DIR}/src")
target_compile_options(cairn_console_assets PRIVATE -Wno-overlength-strings)
