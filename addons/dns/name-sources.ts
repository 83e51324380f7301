/**
 * The sources of DNS records. `watchNames` watches Services, EndpointSlices and Nodes. `LastKnownNames` is
 * the state file, used by the standby and at startup while the API is unavailable.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { isArray, trusted } from '../../lib/api/meta/json.ts'
import type { EndpointSlice, Node, Service } from '../../lib/api/persisted.ts'
import { type Informers, objectKey, splitKey } from '../../lib/client/index.ts'
import type { Files } from '../../lib/platform/files.ts'
import { type DnsRecords, NameTable, type ServiceNames } from './names.ts'
import { sliceServiceLabel, serviceNames } from './service-names.ts'

export interface WatchedNames {
  hasSynced(): boolean
  /** Returns the current records. The cost is proportional to the changes since the last call. */
  table(): NameTable
  /** Increases with each change. */
  version(): number
}

const byService = 'dns-service'

/** Only tracks which Services changed. Their records are rebuilt lazily. */
export function watchNames(informers: Informers, includesNodes: boolean): WatchedNames {
  const table = new NameTable()
  const changed = new Set<string>()
  let version = 0
  const touch = (key: string) => {
    changed.add(key)
    version += 1
  }
  const ofServices = informers.for(services).stale
  const ofSlices = informers.for(endpointSlices).stale
  const serviceOf = ({ metadata }: EndpointSlice) =>
    objectKey(metadata.namespace, metadata.labels?.[sliceServiceLabel] ?? '')
  ofSlices.addIndex(byService, (slice) => [serviceOf(slice)])
  const touchService = ({ metadata }: Service) => touch(objectKey(metadata.namespace, metadata.name))
  ofServices.onChange({ add: touchService, update: touchService, delete: touchService })
  ofSlices.onChange({
    add: (slice) => touch(serviceOf(slice)),
    update: (previous, next) => {
      touch(serviceOf(previous))
      touch(serviceOf(next))
    },
    delete: (slice) => touch(serviceOf(slice)),
  })
  const putNode = ({ metadata, status }: Pick<Node, 'metadata' | 'status'>) => {
    const internal = (status.addresses ?? []).filter(({ type }) => type === 'InternalIP')
    const addresses = internal.map(({ address }) => address)
    if (addresses.join() === (table.nodes.get(metadata.name) ?? []).join()) return
    if (addresses.length > 0) table.nodes.set(metadata.name, addresses)
    else table.nodes.delete(metadata.name)
    version += 1
  }
  // The records of Services are served without waiting for the Nodes informer to sync.
  if (includesNodes)
    informers.for(nodes).onChange({
      add: putNode,
      update: (_, next) => putNode(next),
      delete: ({ metadata }) => putNode({ metadata, status: {} }),
    })
  return {
    hasSynced: () => ofServices.hasSynced() && ofSlices.hasSynced(),
    version: () => version,
    table: () => {
      for (const key of changed) {
        const { namespace = '', name } = splitKey(key)
        const service = ofServices.get(namespace, name)
        if (service) table.put(serviceNames(service, ofSlices.byIndex(byService, key)))
        else table.remove(namespace, name)
      }
      changed.clear()
      return table
    },
  }
}

const formatVersion = 1

/** The state file, reloaded when it changes. */
export class LastKnownNames {
  readonly #files: Files
  readonly #path: string
  #names: NameTable | undefined
  #seen = ''

  constructor(files: Files, path: string) {
    this.#files = files
    this.#path = path
  }

  /** Undefined if the file is missing or unreadable. */
  read(): DnsRecords | undefined {
    const stat = this.#files.stat(this.#path)
    const now = stat === undefined ? '' : `${stat.inode} ${stat.modifiedMs} ${stat.sizeBytes}`
    if (now === this.#seen) return this.#names
    this.#seen = now
    this.#names = this.#parse()
    return this.#names
  }

  /** @throws FilesError */
  write(table: NameTable): void {
    const content = { version: formatVersion, services: table.all(), nodes: [...table.nodes] }
    this.#files.write(this.#path, JSON.stringify(content), { mode: 0o600 })
  }

  #parse(): NameTable | undefined {
    try {
      const parsed: unknown = JSON.parse(this.#files.readText(this.#path))
      if (typeof parsed !== 'object' || parsed === null || !('version' in parsed) || !('services' in parsed))
        return undefined
      if (parsed.version !== formatVersion || !isArray(parsed.services)) return undefined
      const table = new NameTable()
      for (const service of parsed.services) table.put(trusted<ServiceNames>(service))
      // Files from before release 0.6.0 have no `nodes`.
      for (const node of 'nodes' in parsed && isArray(parsed.nodes) ? parsed.nodes : [])
        table.nodes.set(...trusted<[string, string[]]>(node))
      return table
    } catch {
      return undefined // missing or truncated; the API will supply the records
    }
  }
}
