#include "csi/rpc/grpc_server.h"

#include <fmt/core.h>
#include <grpcpp/impl/service_type.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <grpcpp/support/method_handler.h>

#include "base/printable.h"

namespace cairn::csi {
namespace {

grpc::StatusCode grpc_code_of(Errc code) {
  switch (code) {
    case Errc::invalid_argument:
      return grpc::INVALID_ARGUMENT;
    case Errc::not_found:
      return grpc::NOT_FOUND;
    case Errc::already_exists:
      return grpc::ALREADY_EXISTS;
    case Errc::condition_failed:
      return grpc::FAILED_PRECONDITION;
    case Errc::no_space:
      return grpc::RESOURCE_EXHAUSTED;
    case Errc::too_large:
      return grpc::OUT_OF_RANGE;
    case Errc::busy:
      return grpc::ABORTED;
    case Errc::unavailable:
      return grpc::UNAVAILABLE;
    case Errc::permission_denied:
      return grpc::PERMISSION_DENIED;
    case Errc::unauthenticated:
      return grpc::UNAUTHENTICATED;
    default:
      return grpc::INTERNAL;
  }
}

grpc::Status invoke_method(const Method& method, const grpc::ByteBuffer& request, grpc::ByteBuffer& response) {
  // The message travels in a header, and clients limit their size.
  constexpr size_t kMaxMessageBytes = 1500;
  grpc::Slice bytes;
  if (grpc::Status status = request.DumpToSingleSlice(&bytes); !status.ok()) return status;
  const Result<std::string> result = method(std::string(bytes.begin(), bytes.end()));
  if (!result) {
    return {grpc_code_of(result.code()), printable(result.error().message().substr(0, kMaxMessageBytes))};
  }
  const grpc::Slice serialized(*result);
  response = grpc::ByteBuffer(&serialized, 1);
  return grpc::Status::OK;
}

// Registers methods as generated stubs do. Those would need another compiler plugin, and bring gRPC's headers into
// every file of the services.
class MethodService : public grpc::Service {
 public:
  explicit MethodService(const Methods& methods) {
    using Handler = grpc::internal::RpcMethodHandler<MethodService, grpc::ByteBuffer, grpc::ByteBuffer>;
    for (const auto& [path, method] : methods) {
      const auto serve = [&method](MethodService*, grpc::ServerContext*, const grpc::ByteBuffer* request,
                                   grpc::ByteBuffer* response) { return invoke_method(method, *request, *response); };
      // The base class owns both objects.
      AddMethod(new grpc::internal::RpcServiceMethod(path.c_str(), grpc::internal::RpcMethod::NORMAL_RPC,
                                                     new Handler(serve, this)));
    }
  }
};

}  // namespace

Result<void> serve_grpc(const std::string& socket_path, const Methods& methods, const std::function<void()>& wait) {
  MethodService service(methods);
  grpc::ServerBuilder builder;
  builder.AddListeningPort("unix:" + socket_path, grpc::InsecureServerCredentials());
  builder.RegisterService(&service);
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  if (!server) {
    return Error(Errc::io_error, fmt::format("can't listen on {}: its directory must exist and be writable, and the "
                                             "path must have fewer than 108 bytes",
                                             socket_path));
  }
  wait();
  server->Shutdown();
  return {};
}

}  // namespace cairn::csi
