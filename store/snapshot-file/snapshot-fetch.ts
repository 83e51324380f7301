/** Fetches a snapshot from a running Skedia or etcd member with Maintenance.Snapshot. */
import { asError } from '../../lib/platform/assert.ts'
import { type GrpcChannel, grpcCodes } from '../../lib/platform/grpc.ts'
import { AuthenticateRequest, AuthenticateResponse } from '../etcd-protocol/auth.ts'
import { Empty } from '../etcd-protocol/header.ts'
import { SnapshotResponse } from '../etcd-protocol/maintenance.ts'

/** Credentials, required if auth is enabled. */
export interface StoreCredentials {
  readonly name: string
  readonly password: string
}

/** The member rejected the request or ended the stream early. `code` is the gRPC status code. */
export class SnapshotRefused extends Error {
  readonly code: number
  constructor(code: number, message: string) {
    super(message)
    this.name = 'SnapshotRefused'
    this.code = code
  }
}

const authenticateTimeoutMs = 10_000

/**
 * Passes the file's bytes to `write` in order. Resolves with the total size, including the digest.
 * @throws SnapshotRefused, GrpcError, or any error from `write`
 */
export async function fetchSnapshot(
  channel: GrpcChannel,
  options: { readonly user: StoreCredentials | undefined; readonly write: (bytes: Uint8Array) => void },
): Promise<number> {
  const { user, write } = options
  const token = user === undefined ? undefined : await authenticate(channel, user)
  return new Promise((resolve, reject) => {
    const stream = channel.stream('/etcdserverpb.Maintenance/Snapshot', {
      metadata: token === undefined ? undefined : { token },
    })
    let sizeBytes = 0
    let remainingBytes = Number.POSITIVE_INFINITY
    stream.onMessage = (message) => {
      try {
        const response = SnapshotResponse.decode(message)
        write(response.blob)
        sizeBytes += response.blob.length
        remainingBytes = response.remainingBytes
      } catch (error) {
        stream.cancel()
        reject(asError(error))
      }
    }
    stream.onEnd = ({ code, message }) => {
      if (code !== grpcCodes.ok) reject(new SnapshotRefused(code, message))
      else if (remainingBytes > 0)
        reject(new SnapshotRefused(code, `the snapshot ended after ${sizeBytes} bytes`))
      else resolve(sizeBytes)
    }
    stream.send(Empty.encode({}))
    stream.end()
  })
}

/** Returns an auth token. @throws GrpcError */
export async function authenticate(
  channel: GrpcChannel,
  { name, password }: StoreCredentials,
): Promise<string> {
  const request = AuthenticateRequest.encode({ name, password })
  const response = await channel.unary('/etcdserverpb.Auth/Authenticate', request, {
    timeoutMs: authenticateTimeoutMs,
  })
  return AuthenticateResponse.decode(response).token
}
