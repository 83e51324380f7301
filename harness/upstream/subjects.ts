/** The objects of the comparison with kube-apiserver, as `objects/*.yaml` states them. */
import { readdirSync, readFileSync } from 'node:fs'
import { parse } from 'yaml'
import type { KubeObject } from '../../api/kind.ts'
import { trusted } from '../../api/meta/json.ts'

/** A valid object, and what to try with it. Paths are dotted: `spec.containers.0.name`. */
export interface Subject {
  /** Names the object, unless it has a name, and its namespace. */
  readonly name: string
  readonly object: KubeObject
  /** Only these parts are varied; default: all. */
  readonly vary?: readonly string[]
  /** Values to try besides those that `variations.ts` derives, by path. */
  readonly also?: Readonly<Record<string, readonly unknown[]>>
  /** False: the variations are only created, not also sent as updates. */
  readonly updates?: boolean
}

const folder = 'harness/upstream'

/** The names of the files, without their ending. */
export function topics(): readonly string[] {
  return readdirSync(`${folder}/objects`).map((file) => file.replace(/\.yaml$/, ''))
}

export function subjectsOf(topic: string): readonly Subject[] {
  return trusted(parse(readFileSync(`${folder}/objects/${topic}.yaml`, 'utf8')))
}

/** Where kube-apiserver's answers to a topic are kept. */
export function answersPath(topic: string): string {
  return `${folder}/answers/${topic}.tsv`
}
