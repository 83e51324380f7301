/** Loads the test objects from `objects/*.yaml`. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { type SupportedVersion, latestVersion, oldestVersion } from '../../lib/api/features.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { parseOutcomes } from './outcome-file.ts'

/** A valid object and the variations to try. Paths are dotted: `spec.containers.0.name`. */
export interface BaseObject {
  /** The name of the namespace, and the default name of the object. */
  readonly name: string
  readonly object: KubeObject
  /** The paths to vary. Defaults to all. */
  readonly vary?: readonly string[]
  /** Extra values to try, by path, in addition to those from `variations.ts`. */
  readonly also?: Readonly<Record<string, readonly unknown[]>>
  /** The first release that accepts the object. Default: the oldest. */
  readonly since?: SupportedVersion
  /** If false, variations are sent only as creates. */
  readonly updates?: boolean
}

const directory = 'test/upstream'

/** The file names in `objects/`, without extensions. */
export function objectTopics(): readonly string[] {
  return readdirSync(`${directory}/objects`).map((file) => file.replace(/\.yaml$/, ''))
}

export function baseObjectsOf(
  topic: string,
  version: SupportedVersion = latestVersion,
): readonly BaseObject[] {
  const all = trusted<BaseObject[]>(parse(readFileSync(`${directory}/objects/${topic}.yaml`, 'utf8')))
  return all.filter(({ since = version }) => since <= version)
}

/**
 * The file of a topic's outcomes. The file of a later release has only the outcomes that differ from those of
 * the oldest release.
 */
export function outcomesPath(topic: string, version: SupportedVersion): string {
  return `${directory}/outcomes/${version === oldestVersion ? '' : `${version}/`}${topic}.tsv`
}

export function readOutcomes(topic: string, version: SupportedVersion): ReadonlyMap<string, string> {
  const paths = [outcomesPath(topic, oldestVersion), outcomesPath(topic, version)]
  return new Map(paths.filter(existsSync).flatMap((path) => [...parseOutcomes(readFileSync(path, 'utf8'))]))
}
