# cmake -DINPUT=FILE -DOUTPUT=FILE.cc -DHEADER=a/b.h -DFUNCTION=cairn::a::name -P embed_text.cmake
#
# Writes a source that defines `std::string_view FUNCTION()` as the text of INPUT.
file(READ "${INPUT}" text)
file(WRITE "${OUTPUT}" "#include \"${HEADER}\"\nstd::string_view ${FUNCTION}() { return R\"embedded(${text})embedded\"; }\n")
