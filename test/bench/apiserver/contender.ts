/** One apiserver and its store: Skedia's, or kube-apiserver on etcd. */
import type { ClientHttp2Session } from 'node:http2'
import { tmpdir } from 'node:os'
import { componentV8Flags, mallocEnvironment } from '../../../cluster/definition/memory-settings.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { KubeApiserver } from '../../e2e/kube-apiserver.ts'
import { RealStoreCluster, type StoreProgram } from '../../../harness/real/store-cluster.ts'

export interface Contender {
  readonly name: string
  readonly members: number
  readonly store: RealStoreCluster
  readonly server: KubeApiserver
  readonly sessions: ClientHttp2Session[]
}

export function contender(program: StoreProgram, binary: string, port: number, members: number): Contender {
  const dir = `${tmpdir()}/skedia-bench-apiserver-${port}`
  const store = new RealStoreCluster({ program, dir: `${dir}-store`, basePort: port + 1 })
  const urls = Array.from({ length: members }, (_, index) => store.clientUrl(index))
  const own =
    program === 'skedia'
      ? { ...asSupervised(binary), etcdUrls: urls.map((url) => url.replace('http', 'skedia')) }
      : { etcdUrls: urls }
  const platform = createNodePlatform({ component: 'bench', logLevel: 'silent' })
  const server = new KubeApiserver(platform, {
    binary,
    dir,
    port,
    ...own,
  })
  return { name: program === 'skedia' ? 'Skedia' : 'kube-apiserver', members, store, server, sessions: [] }
}

/** Starts the API server with the V8 and malloc settings that `skedia up` gives it. */
function asSupervised(bin: string): { readonly binary: string; readonly leadingArgs: readonly string[] } {
  const variables = Object.entries(mallocEnvironment('supervised')).map((pair) => pair.join('='))
  const node = [process.execPath, ...componentV8Flags('apiserver', 0)]
  return { binary: '/usr/bin/env', leadingArgs: [...variables, ...node, bin, 'apiserver'] }
}
