/**
 * Common printer columns and placeholders for missing values.
 *
 * Source: kubernetes pkg/printers/internalversion/printers.go.
 */
import type { TableColumn } from '../kind.ts'
import type { Container, LabelSelector } from '../types.ts'
import type { HasMetadata } from './owner.ts'
import { formatLabelSelector } from './selector.ts'
import { age } from './time.ts'

type Cell<T> = (object: T, nowMs: number) => string | number | boolean | null

export const none = '<none>'
export const unset = '<unset>'
export const unknownText = '<unknown>'

interface ColumnOptions {
  readonly type?: TableColumn<unknown>['type']
  readonly format?: string
  readonly wide?: boolean
}

/** Defines a column. By default it has type string and is always shown. */
export function column<T>(
  name: string,
  description: string,
  cell: Cell<T>,
  options: ColumnOptions = {},
): TableColumn<T> {
  return {
    name,
    type: options.type ?? 'string',
    format: options.format ?? '',
    description,
    priority: options.wide === true ? 1 : 0,
    cell,
  }
}

/** `Name`, the first column of most tables. */
export function nameColumn<T extends HasMetadata>({
  description = 'Name must be unique within a namespace.',
  wide = false,
  suffix = (_object: T): string => '',
} = {}): TableColumn<T> {
  const cell = (object: T) => (object.metadata.name ?? '') + suffix(object)
  return column('Name', description, cell, { format: 'name', wide })
}

export function ageColumn<T extends HasMetadata>(): TableColumn<T> {
  const description =
    'CreationTimestamp is a timestamp representing the server time when this object was created.'
  return column('Age', description, (object, nowMs) => age(object.metadata?.creationTimestamp, nowMs))
}

/** `Created At`, for kinds whose table shows nothing else. */
export function createdAtColumn<T extends HasMetadata>(): TableColumn<T> {
  const description =
    'CreationTimestamp is a timestamp representing the server time when this object was created.'
  return column('Created At', description, (object) => object.metadata?.creationTimestamp ?? unknownText, {
    type: 'date',
    format: 'date-time',
  })
}

export function nameAndAge<T extends HasMetadata>(): readonly TableColumn<T>[] {
  return [nameColumn<T>(), ageColumn<T>()]
}

/** `Containers`, `Images` and `Selector`, the wide columns of the workloads. */
export function workloadColumns<T>(
  containersOf: (object: T) => readonly Container[] | undefined,
  selectorOf?: (object: T) => LabelSelector | undefined,
): readonly TableColumn<T>[] {
  const columns: TableColumn<T>[] = [
    column(
      'Containers',
      'Names of each container in the template.',
      (object) => (containersOf(object) ?? []).map((container) => container.name).join(','),
      { wide: true },
    ),
    column(
      'Images',
      'Images referenced by each container in the template.',
      (object) => (containersOf(object) ?? []).map((container) => container.image ?? '').join(','),
      { wide: true },
    ),
  ]
  if (selectorOf !== undefined) {
    columns.push(
      column('Selector', 'Label selector for pods.', (object) => formatLabelSelector(selectorOf(object)), {
        wide: true,
      }),
    )
  }
  return columns
}

/** `a=1,b=2`, or `<none>`. */
export function formatLabels(labels: { readonly [key: string]: string } | undefined): string {
  const pairs = Object.entries(labels ?? {}).map(([key, value]) => `${key}=${value}`)
  return pairs.sort().join(',') || none
}
