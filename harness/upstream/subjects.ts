/** Loads the test objects from `objects/*.yaml`. */
import { readdirSync, readFileSync } from 'node:fs'
import { parse } from 'yaml'
import type { KubeObject } from '../../api/kind.ts'
import { trusted } from '../../api/meta/json.ts'

/** A valid object and the variations to try. Paths are dotted: `spec.containers.0.name`. */
export interface Subject {
  /** The name of the namespace, and the default name of the object. */
  readonly name: string
  readonly object: KubeObject
  /** The paths to vary. Defaults to all. */
  readonly vary?: readonly string[]
  /** Extra values to try, by path, in addition to those from `variations.ts`. */
  readonly also?: Readonly<Record<string, readonly unknown[]>>
  /** If false, variations are sent only as creates. */
  readonly updates?: boolean
}

const directory = 'harness/upstream'

/** The file names in `objects/`, without extensions. */
export function topics(): readonly string[] {
  return readdirSync(`${directory}/objects`).map((file) => file.replace(/\.yaml$/, ''))
}

export function subjectsOf(topic: string): readonly Subject[] {
  return trusted(parse(readFileSync(`${directory}/objects/${topic}.yaml`, 'utf8')))
}

/** The path of the recorded outcomes for a topic. */
export function outcomesPath(topic: string): string {
  return `${directory}/outcomes/${topic}.tsv`
}
