/** Sends a gRPC client's unary calls through the store's JSON gateway. Streams still use gRPC. */
import { defined, messageOf } from '../../../../lib/platform/assert.ts'
import { withDeadline } from '../../../../lib/platform/clock.ts'
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import { type GrpcChannel, GrpcError, grpcCodes } from '../../../../lib/platform/grpc.ts'
import { formatAddress, type Network } from '../../../../lib/platform/network.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import { readAllText } from '../../../../lib/platform/async/read-all.ts'
import { etcdMethods } from '../../../../store/etcd-protocol/methods.ts'

export function throughGateway({ network, clock }: Platform): Network {
  const grpcChannel: Network['grpcChannel'] = (options) => {
    const channel = network.grpcChannel(options)
    const http = network.httpClient(options)
    const post = async (path: string, body: string, signal: AbortSignal) => {
      const url = `https://${formatAddress(options.address)}${path}`
      const response = await http.request({ method: 'POST', url, body, signal })
      const text = await readAllText(response.body, { sizeBytesMax: options.messageBytesMax, signal })
      return { status: response.status, text }
    }
    const unary: GrpcChannel['unary'] = async (path, message, { timeoutMs = 5000, signal } = {}) => {
      const method = defined(etcdMethods.get(path), `the method ${path}`)
      const body = JSON.stringify(method.request.jsonFromBytes(message))
      const deadline = { clock, timeoutMs, attempted: path, parent: signal }
      const { status, text } = await withDeadline(deadline, (either) =>
        post(defined(method.http[0], `a gateway path for ${path}`), body, either),
      ).catch((error: unknown) => {
        throw signal?.aborted ? signal.reason : failure(grpcCodes.unavailable, error)
      })
      if (status === 503 && !text.startsWith('{')) throw failure(grpcCodes.unavailable, text)
      const json: Readonly<Record<string, unknown>> = JSON.parse(text)
      if (status !== 200) throw failure(Number(json['code']), json['message'])
      sometimes('store: the gateway serves a request')
      return method.response.bytesFromJson(json)
    }
    const close = (): void => {
      http.close()
      channel.close()
    }
    return { unary, stream: (path, call) => channel.stream(path, call), close }
  }
  return { ...network, grpcChannel }
}

function failure(code: number, cause: unknown): GrpcError {
  return new GrpcError({ code, message: messageOf(cause), maybeDelivered: true })
}
