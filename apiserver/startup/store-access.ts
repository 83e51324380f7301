/**
 * kube-apiserver's `--etcd-*` flags. The URL scheme selects the protocol: `skedia://` for the native one,
 * `http://` or `https://` for etcd's v3 API.
 */
import { type Command, InvalidArgumentError } from 'commander'
import { registryPrefix } from './store-connection.ts'
import { parseServers } from './store-servers.ts'

/** Adds `--etcd-servers`, `--etcd-cafile`, `--etcd-certfile`, `--etcd-keyfile` and `--etcd-prefix`. */
export function addStoreFlags(command: Command): Command {
  return command
    .requiredOption(
      '--etcd-servers <url,…>',
      "store members: skedia://<ip>:<port> for the native protocol, http(s)://<ip>:<port> for etcd's",
      parseServers,
    )
    .option('--etcd-cafile <file>', 'CA that verifies the store; without it, skedia:// does not use TLS')
    .option('--etcd-certfile <file>', 'client certificate for the store')
    .option('--etcd-keyfile <file>', 'private key for --etcd-certfile')
    .option('--etcd-prefix <path>', 'prefix of all keys in the store', parsePrefix, registryPrefix)
}

function parsePrefix(text: string): string {
  const prefix = `/${text.replace(/^\/+|\/+$/g, '')}`
  if (prefix === '/') throw new InvalidArgumentError('expected a path such as /registry.')
  return prefix
}
