/**
 * Maps an apiVersion and kind to a resource, first among the built-in kinds and then through discovery. Only
 * the group and kind must match, so references to older versions still resolve.
 */
import { commonKinds } from '../../lib/api/catalog.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { isArray, valueAt } from '../../lib/api/meta/json.ts'
import { parseApiVersion } from '../../lib/api/meta/owner.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ReadClient } from './read-client.ts'

/** Undefined when the server has no such kind. @throws ApiError, NetworkError */
export async function findResource(
  client: ReadClient,
  reference: { readonly apiVersion?: string | undefined; readonly kind: string },
): Promise<Resource | undefined> {
  const { group, version } = parseApiVersion(reference.apiVersion ?? '')
  const { kind } = reference
  const known = commonKinds.find((each) => each.group === group && each.kind === kind)
  if (known || group === '') return known
  return (await discover(client, { group, version })).find((each) => each.kind === kind)
}

async function discover(
  client: ReadClient,
  { group, version }: { readonly group: string; readonly version: string },
): Promise<readonly Resource[]> {
  const found = valueAt(await readIfThere(client, `/apis/${group}/${version}`), ['resources'])
  return (isArray(found) ? found : [])
    .map((each) => {
      const resource = valueAt(each, ['name'])
      const kind = valueAt(each, ['kind'])
      if (typeof resource !== 'string' || typeof kind !== 'string' || resource.includes('/')) return undefined
      return { group, version, kind, resource, namespaced: valueAt(each, ['namespaced']) === true }
    })
    .filter(isDefined)
}

async function readIfThere(client: ReadClient, path: string): Promise<unknown> {
  try {
    return await client.read(path)
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error
  }
}
