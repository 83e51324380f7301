/** Reads manifests and applies them, as `kubectl apply --server-side --force-conflicts -f` does. */
import { isUtf8 } from 'node:buffer'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { fieldOf, trusted } from '../../lib/api/meta/json.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import { parseYamlDocuments } from '../../lib/api/meta/yaml.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { groupVersionPath } from '../../lib/client/resource-client.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { decodeTextFile } from '../../lib/platform/encoding/text-encoding.ts'
import type { ApiClient } from './clients/types.ts'
import { toApiFields } from './foreign-objects.ts'
import { type RenderOptions, rendererOf, runRenderer } from './renderers.ts'
import type { Cluster, Manifest } from './types.ts'

export type NamedObject = ApiObject & { readonly metadata: { readonly name: string } }

const nestingMax = 1000
/** Applied first, because other objects depend on them. */
const firstKinds = ['Namespace', customResourceDefinitions.kind]

/** @throws Error that names the invalid file and document */
export function readManifests(
  manifests: readonly Manifest[],
  options: RenderOptions = {},
): readonly NamedObject[] {
  return manifests.flatMap((manifest) => {
    const path = pathOf(manifest)
    if (path === undefined) return objectsOf(manifest)
    const command = rendererOf(path, options)
    if (command === undefined) return filesAt(path).flatMap(readFile)
    return parseManifests(runRenderer(command), command.join(' ')).filter(isInstalled)
  })
}

/**
 * The path that a string or URL names, or else undefined. A URL may be one of jsdom, which is not an instance
 * of Node's class.
 */
export function pathOf(manifest: unknown): string | undefined {
  if (typeof manifest === 'string') return manifest
  return Object.prototype.toString.call(manifest) === '[object URL]'
    ? fileURLToPath(String(manifest))
    : undefined
}

/** Helm's hooks for other occasions are left out, and so are hook Jobs, which would run no process. */
function isInstalled({ kind, metadata }: NamedObject): boolean {
  const hook = metadata.annotations?.['helm.sh/hook']
  return hook === undefined || (hook.includes('install') && kind !== 'Job' && kind !== 'Pod')
}

function filesAt(path: string): readonly string[] {
  if (!statSync(resolve(path)).isDirectory()) return [path]
  const names = readdirSync(path).filter((name) => /\.(ya?ml|json)$/i.test(name))
  if (names.length === 0)
    throw new Error(`cannot read manifests from ${path}: it has no .yaml, .yml or .json file`)
  return names.sort().map((name) => join(path, name))
}

function readFile(path: string): readonly NamedObject[] {
  const bytes = readFileSync(path)
  const objects = parseManifests(decodeTextFile(bytes), path)
  // A comment in another encoding does no harm.
  const damaged = isUtf8(bytes)
    ? undefined
    : objects.find((object) => stringifyJson(object).includes('\ufffd'))
  if (damaged)
    throw new Error(
      `cannot read ${damaged.kind} ${damaged.metadata.name} in ${path}: it is not UTF-8; save the file as UTF-8`,
    )
  return objects
}

/** `source` names the text in an error. */
export function parseManifests(text: string, source: string): readonly NamedObject[] {
  const documents: (readonly NamedObject[])[] = []
  // Files that were concatenated keep their byte order marks.
  const unmarked = text.replace(/^\ufeff/gm, '')
  try {
    for (const { value } of parseYamlDocuments(unmarked, nestingMax)) documents.push(objectsOf(value))
  } catch (error) {
    const line = text.split('\n').findIndex((one) => /^[ -]*([\w./-]+:)?\u00a0/.test(one)) + 1
    const hint = line > 0 ? `; line ${line} has a no-break space, which YAML does not take for a space` : ''
    throw new Error(`cannot read document ${documents.length + 1} of ${source}: ${messageOf(error)}${hint}`, {
      cause: error,
    })
  }
  return documents.flat()
}

function objectsOf(value: unknown): readonly NamedObject[] {
  const items = fieldOf(value, 'items')
  const kind = fieldOf(value, 'kind')
  if (Array.isArray(items) && String(kind).endsWith('List')) return items.flatMap(objectsOf)
  const needed = [fieldOf(value, 'apiVersion'), kind, fieldOf(fieldOf(value, 'metadata'), 'name')]
  if (needed.every((field) => typeof field === 'string')) return [toApiFields(trusted<NamedObject>(value))]
  throw new Error(
    `a manifest needs apiVersion, kind and metadata.name, found ${JSON.stringify(value)?.slice(0, 200)}`,
  )
}

/** @throws Error for the first rejected object, with the API error as its `cause` */
export async function applyObjects(
  cluster: Pick<Cluster, 'client' | 'waitFor'>,
  objects: readonly NamedObject[],
): Promise<void> {
  const { client } = cluster
  for (const object of objects.filter(isFirst)) await applyObject(client, object)
  for (const { metadata } of objects.filter(({ kind }) => kind === customResourceDefinitions.kind))
    await cluster.waitFor(`${metadata.name} to be served`, () => assertServed(client, metadata.name))
  for (const object of objects.filter((object) => !isFirst(object))) await applyObject(client, object)
}

/** Whether other objects may depend on this one. */
export function isFirst({ kind }: NamedObject): boolean {
  return firstKinds.includes(kind)
}

/** Does not wait for finalizers. */
export async function deleteObjects(client: ApiClient, objects: readonly NamedObject[]): Promise<void> {
  for (const object of objects) {
    const { name, namespace = 'default' } = object.metadata
    await client
      .resource(await discover(client, object), namespace)
      .delete(name, { propagationPolicy: 'Background' })
  }
}

/**
 * The stored form of `object`, if there is one. There is none if the cluster does not serve the object's
 * kind.
 */
export async function findStoredObject(
  client: ApiClient,
  object: NamedObject,
): Promise<ApiObject | undefined> {
  const { name, namespace = 'default' } = object.metadata
  try {
    return await client.resource(await discover(client, object), namespace).get(name)
  } catch (error) {
    if (isNotFound(error) || error instanceof UnknownKind) return undefined
    throw error
  }
}

class UnknownKind extends Error {}

async function assertServed(client: ApiClient, name: string): Promise<true> {
  const { spec, status } = await client.resource(customResourceDefinitions).get(name)
  const conditions = status?.conditions ?? []
  if (!conditions.some(({ type, status }) => type === 'Established' && status === 'True'))
    throw new Error(`it is not Established: ${conditions.map(({ message }) => message).join('; ')}`)
  for (const version of spec.versions.filter(({ served }) => served))
    await discover(client, { apiVersion: `${spec.group}/${version.name}`, kind: spec.names.kind })
  return true
}

export async function applyObject(
  client: ApiClient,
  object: NamedObject,
  { dryRun = false } = {},
): Promise<void> {
  const { name, namespace = 'default' } = object.metadata
  try {
    const options = { type: 'apply', force: true, fieldManager: 'skedia', fieldValidation: 'Strict' } as const
    await client
      .resource(await discover(client, object), namespace)
      .patch(name, object, { ...options, dryRun })
  } catch (error) {
    throw new Error(`cannot apply ${object.kind} ${name}: ${messageOf(error)}`, { cause: error })
  }
}

async function discover(
  client: ApiClient,
  { apiVersion, kind }: Pick<ApiObject, 'apiVersion' | 'kind'>,
): Promise<Resource<ApiObject>> {
  const [version = '', group = ''] = apiVersion.split('/').reverse()
  const list = await client.read(groupVersionPath({ group, version })).catch((error: unknown) => {
    if (!isNotFound(error)) throw error
  })
  const served = trusted<readonly { name: string; kind: string; namespaced: boolean }[]>(
    fieldOf(list, 'resources') ?? [],
  )
  const found = served.find((one) => one.kind === kind && !one.name.includes('/'))
  const near = served.find((one) => one.kind.toLowerCase() === kind.toLowerCase())?.kind
  const advice = near ? `did you mean ${near}?` : 'apply its CustomResourceDefinition too'
  if (!found) throw new UnknownKind(`${apiVersion} has no kind ${kind}; ${advice}`)
  return { group, version, kind, resource: found.name, namespaced: found.namespaced }
}
