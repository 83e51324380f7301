/** What a list and a watch must return, given the log. Source: Kubernetes' "API Concepts". */
import { fieldText, matchesFields, parseFieldSelector } from '../../api/meta/field-selector.ts'
import { matchesLabels, parseLabelSelector } from '../../api/meta/selector.ts'
import type { SelectorOptions } from '../index.ts'
import type { Collection } from './api-backend.ts'
import { atRevision, indexAfter, type ObjectChange, type ObjectLog, type LoggedObject } from './object-log.ts'

export interface ModelWatchEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED'
  readonly object: LoggedObject
}

/** The objects that one request selects. */
export class ModelSelection {
  readonly matches: (object: LoggedObject) => boolean
  readonly #objects: ObjectLog
  readonly #collection: Collection

  constructor(objects: ObjectLog, collection: Collection, options: SelectorOptions) {
    const { kind, namespace } = collection
    const labels = parseLabelSelector(options.labelSelector ?? '')
    const fields = parseFieldSelector(options.fieldSelector ?? '')
    this.#objects = objects
    this.#collection = collection
    this.matches = (object) =>
      (namespace === undefined || object.metadata.namespace === namespace) &&
      matchesLabels(labels, object.metadata.labels) &&
      matchesFields(fields, (field) => fieldText(kind, object, field))
  }

  listAt(revision: number): LoggedObject[] {
    return this.#objects
      .list(this.#collection.kind, this.#collection.namespace, revision)
      .filter(this.matches)
  }

  *eventsAfter(revision: number): Generator<ModelWatchEvent, undefined> {
    const changes = this.#objects.changesOf(this.#collection.kind)
    for (let index = indexAfter(changes, revision); index < changes.length; index += 1) {
      const change = changes[index]
      const event = change && this.eventOf(change)
      if (event) yield event
    }
    return undefined
  }

  /**
   * An object that starts or stops matching is added or deleted. A deletion shows the last matching state.
   */
  eventOf({ before, after, revision }: ObjectChange): ModelWatchEvent | undefined {
    const didMatch = before !== undefined && this.matches(before)
    if (after && this.matches(after)) return { type: didMatch ? 'MODIFIED' : 'ADDED', object: after }
    return didMatch ? { type: 'DELETED', object: atRevision(before, revision) } : undefined
  }
}
