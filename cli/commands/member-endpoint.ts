/** The flags for connecting to one Skedia or etcd member, and the resulting gRPC channel. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { GrpcChannel } from '../../lib/platform/grpc.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { parseStoreUrl, type StoreUrl } from '../../store/startup/flags.ts'

export interface EndpointFlags {
  readonly endpoints: StoreUrl
  readonly cacert?: string
  readonly cert?: string
  readonly key?: string
  readonly user?: { readonly name: string; readonly password: string }
}

const defaultEndpoint = 'http://127.0.0.1:2379'
const connectTimeoutMs = 5_000
const messageBytesMax = 16 * 1024 * 1024

export function addEndpointFlags(command: Command): Command {
  return command
    .addOption(
      new Option('--endpoints <url>', 'URL of one Skedia or etcd member')
        .argParser(parseEndpoint)
        .default(parseEndpoint(defaultEndpoint), defaultEndpoint),
    )
    .option('--cacert <file>', 'CA certificate for verifying the member')
    .option('--cert <file>', 'client certificate')
    .option('--key <file>', 'client key')
    .option('--user <name:password>', 'a user with the root role, if authentication is enabled', parseUser)
}

/** Parses a URL, or a bare address as etcdctl accepts. */
function parseEndpoint(text: string): StoreUrl {
  if (text.includes(',')) throw new InvalidArgumentError('expected a single endpoint.')
  return parseStoreUrl(text.includes('://') ? text : `http://${text}`)
}

function parseUser(text: string): EndpointFlags['user'] {
  const at = text.indexOf(':')
  if (at < 1) throw new InvalidArgumentError('expected <name>:<password>.')
  return { name: text.slice(0, at), password: text.slice(at + 1) }
}

/** The caller closes the channel. @throws FilesError if a certificate cannot be read */
export function openChannel(platform: Platform, flags: EndpointFlags): GrpcChannel {
  const { address, isSecure } = flags.endpoints
  return platform.network.grpcChannel({
    address,
    tls: isSecure ? identityOf(platform, flags) : undefined,
    connectTimeoutMs,
    messageBytesMax,
  })
}

function identityOf({ files }: Platform, { cacert, cert, key }: EndpointFlags) {
  return {
    ...(cacert === undefined ? {} : { certificateAuthority: files.readText(cacert) }),
    ...(cert === undefined ? {} : { certificate: files.readText(cert) }),
    ...(key === undefined ? {} : { privateKey: files.readText(key) }),
  }
}
