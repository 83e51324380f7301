/**
 * Manages a cluster's context in the user's kubeconfig. Its entries are recognized by their certificate
 * paths. Other entries and comments are preserved.
 */
import { type Document, isSeq, parseDocument } from 'yaml'
import { isArray, isObject, valueAt } from '../../../lib/api/meta/json.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { clusterPaths } from '../../definition/cluster-file.ts'
import { contextNameOf, endpointOf } from '../../definition/configuration.ts'
import { kubeconfigObject } from '../../definition/kubeconfig-file.ts'
import type { FoundCluster } from '../directory/location.ts'
import type { Shell } from '../../host/shell.ts'

const lists = ['clusters', 'users', 'contexts'] as const
const linksMax = 10

/** The first file of `KUBECONFIG` that is not a cluster's own, or `~/.kube/config`. */
export function userKubeconfigPath({ env, cwd }: Shell, files: Files): string {
  const named = (env['KUBECONFIG'] ?? '')
    .split(':')
    .filter((path) => path !== '')
    .map((path) => resolved(cwd, path))
  const theirs = named.find((path) => !files.exists(clusterPaths(directoryOf(path)).clusterFile))
  return theirs ?? `${env['HOME'] || '/root'}/.kube/config`
}

/**
 * Adds the context or updates its address.
 * @returns a message that describes the result
 */
export function mergeContext(files: Files, found: FoundCluster, path: string): string {
  const { pki, mergedInto } = clusterPaths(found.dir)
  try {
    const document = read(files, path)
    const name = ownName(document, found) ?? freeName(document, found)
    const credentials = {
      type: 'files',
      ca: `${pki}/ca.crt`,
      certificate: `${pki}/admin.crt`,
      key: `${pki}/admin.key`,
    } as const
    const own = kubeconfigObject({ name, server: endpointOf(found.cluster), credentials })
    if (namesIn(document, 'contexts').length === 0) document.set('current-context', name)
    for (const list of lists) {
      const names = namesIn(document, list)
      if (names.length === 0) document.set(list, document.createNode(own[list]))
      else if (!names.includes(name)) document.addIn([list], document.createNode(own[list][0]))
    }
    document.setIn(
      ['clusters', namesIn(document, 'clusters').indexOf(name), 'cluster', 'server'],
      endpointOf(found.cluster),
    )
    write(files, path, document)
    files.write(mergedInto, path)
    return document.get('current-context') === name
      ? `context ${name} is the current one in ${path}`
      : `context ${name} is in ${path} · kubectl config use-context ${name}`
  } catch (error) {
    return `no context was added to ${path}: ${messageOf(error)}`
  }
}

/** Reverts `mergeContext`. @returns a message if it fails */
export function removeContext(files: Files, found: FoundCluster, path: string): string | undefined {
  try {
    const document = read(files, path)
    const name = ownName(document, found)
    if (name === undefined) return undefined
    for (const list of lists) {
      const index = namesIn(document, list).indexOf(name)
      if (index >= 0) document.deleteIn([list, index])
    }
    if (document.get('current-context') === name) document.delete('current-context')
    write(files, path, document)
    return undefined
  } catch (error) {
    return `the cluster's context stays in ${path}: ${messageOf(error)}`
  }
}

function ownName(document: Document, { dir }: FoundCluster): string | undefined {
  const isOwn = (_: string, index: number) =>
    document.getIn(['clusters', index, 'cluster', 'certificate-authority']) ===
    `${clusterPaths(dir).pki}/ca.crt`
  return namesIn(document, 'clusters').find(isOwn)
}

function freeName(document: Document, { cluster }: FoundCluster): string {
  const usual = contextNameOf(cluster)
  return lists.some((list) => namesIn(document, list).includes(usual)) ? `${usual}-${cluster.id}` : usual
}

function namesIn(document: Document, list: string): readonly string[] {
  const entries = document.get(list)
  return isSeq(entries) ? entries.items.map((_, index) => String(entries.getIn([index, 'name']))) : []
}

function read(files: Files, path: string): Document {
  if (files.exists(`${path}.lock`)) throw new Error(`another program holds ${path}.lock`)
  const text = files.exists(path) ? files.readText(path) : ''
  const document = parseDocument(text.trim() === '' ? 'apiVersion: v1\nkind: Config\n' : text)
  const [error] = document.errors
  // The parser's own message quotes the line, which may hold a credential.
  if (error !== undefined) throw new Error(`line ${error.linePos?.[0].line} is not valid YAML`)
  const content: unknown = document.toJS()
  if (
    !isObject(content) ||
    (content['kind'] ?? 'Config') !== 'Config' ||
    !lists.every((list) => isArray(valueAt(content, [list]) ?? []))
  )
    throw new Error('it is not a kubeconfig')
  return document
}

/** Preserves symlinks, and the file's mode and owner, also under sudo. */
function write(files: Files, path: string, document: Document): void {
  let target = path
  for (let links = 0; links < linksMax && files.stat(target)?.type === 'symlink'; links += 1)
    target = resolved(directoryOf(target), files.readLink(target))
  const before = files.stat(target)
  if (before !== undefined && before.type !== 'file') throw new Error('it is not a regular file')
  // kubectl reads a file that begins with a brace as strict JSON.
  const isJson = before !== undefined && files.readText(target).trimStart().startsWith('{')
  const text = isJson
    ? `${JSON.stringify(document, undefined, 2)}\n`
    : document.toString({ indentSeq: false, lineWidth: 0 })
  files.makeDirectory(directoryOf(target))
  files.write(target, text, { mode: before?.mode ?? 0o600 })
  if (before !== undefined && files.stat(target)?.uid !== before.uid)
    files.chown(target, before.uid, before.gid)
}

function resolved(directory: string, path: string): string {
  return path.startsWith('/') ? path : `${directory}/${path}`
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/')) || '/'
}
