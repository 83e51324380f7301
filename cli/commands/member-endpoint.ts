/** How a verb reaches one running store member, or one of an etcd: its flags and its channel. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { GrpcChannel } from '../../platform/grpc.ts'
import type { Platform } from '../../platform/platform.ts'
import { parseStoreUrl, type StoreUrl } from '../components/store/flags.ts'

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
      new Option('--endpoints <url>', 'one member, also of an etcd')
        .argParser(parseEndpoint)
        .default(parseEndpoint(defaultEndpoint), defaultEndpoint),
    )
    .option('--cacert <file>', 'who issued the certificate of the member')
    .option('--cert <file>', 'our certificate')
    .option('--key <file>', 'its key')
    .option('--user <name:password>', 'a user with the role root, where auth is on', parseUser)
}

/** A URL, or a bare address as etcdctl takes it. */
function parseEndpoint(text: string): StoreUrl {
  if (text.includes(',')) throw new InvalidArgumentError('one member is asked: give one.')
  return parseStoreUrl(text.includes('://') ? text : `http://${text}`)
}

function parseUser(text: string): EndpointFlags['user'] {
  const at = text.indexOf(':')
  if (at < 1) throw new InvalidArgumentError('expected <name>:<password>.')
  return { name: text.slice(0, at), password: text.slice(at + 1) }
}

/** To be closed. @throws FilesError when a certificate cannot be read */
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
