/**
 * Builds the Table responses that `kubectl get` prints. `includeObject` selects whether each row carries the
 * object's metadata, the whole object or neither.
 * Source: k8s.io/apiserver pkg/endpoints/handlers/response.go, k8s.io/apimachinery pkg/apis/meta/v1 Table.
 */
import { fieldOf } from '../lib/api/meta/json.ts'
import { badRequest } from '../lib/api/meta/status.ts'
import type { Kind, KubeObject } from '../lib/api/kind.ts'

export type IncludeObject = 'Metadata' | 'Object' | 'None'

export interface TableOptions {
  /** `v1` or `v1beta1`. */
  readonly version: string
  readonly includeObject: IncludeObject
  readonly nowMs: number
  /** Whether to include column definitions. A watch sends them only in its first event. */
  readonly withDefinitions: boolean
}

/** @throws ApiError 400 */
export function parseIncludeObject(text: string | null): IncludeObject {
  if (text === null || text === '') return 'Metadata'
  if (text === 'Metadata' || text === 'Object' || text === 'None') return text
  throw badRequest(`unrecognized includeObject value: ${JSON.stringify(text)}`)
}

export function tableOf(
  kind: Kind,
  objects: readonly KubeObject[],
  listMeta: Readonly<Record<string, unknown>>,
  options: TableOptions,
): Readonly<Record<string, unknown>> {
  return {
    kind: 'Table',
    apiVersion: `meta.k8s.io/${options.version}`,
    metadata: listMeta,
    columnDefinitions: options.withDefinitions ? definitionsOf(kind) : null,
    rows: objects.map((object) => tableRowOf(kind, object, options)),
  }
}

/** Converts an object to PartialObjectMetadata. */
export function partialMetadata(object: KubeObject, version = 'v1'): Readonly<Record<string, unknown>> {
  return {
    kind: 'PartialObjectMetadata',
    apiVersion: `meta.k8s.io/${version}`,
    metadata: object.metadata,
  }
}

function definitionsOf(kind: Kind): readonly Readonly<Record<string, unknown>>[] {
  return kind.columns.map((column) => ({
    name: column.name,
    type: column.type,
    format: column.format ?? (column.name === 'Name' ? 'name' : ''),
    description: column.description,
    priority: column.priority,
  }))
}

export function tableRowOf(
  kind: Kind,
  object: KubeObject,
  options: TableOptions,
): Readonly<Record<string, unknown>> {
  return {
    cells: kind.columns.map((column) => column.cell(object, options.nowMs)),
    ...conditionsOf(kind, object),
    ...rowObject(object, options),
  }
}

function rowObject(object: KubeObject, options: TableOptions): Readonly<Record<string, unknown>> {
  if (options.includeObject === 'None') return {}
  return {
    object: options.includeObject === 'Object' ? object : partialMetadata(object, options.version),
  }
}

/** Finished pods are marked so that clients may hide them. */
function conditionsOf(kind: Kind, object: KubeObject): Readonly<Record<string, unknown>> {
  if (kind.group !== '' || kind.resource !== 'pods') return {}
  const phase = fieldOf(object['status'], 'phase')
  if (phase === 'Succeeded')
    return {
      conditions: [
        {
          type: 'Completed',
          status: 'True',
          reason: 'Succeeded',
          message: 'The pod has completed successfully.',
        },
      ],
    }
  if (phase === 'Failed')
    return {
      conditions: [{ type: 'Completed', status: 'True', reason: 'Failed', message: 'The pod failed.' }],
    }
  return {}
}
