/** Finds the model that `skedia replay --model` names. */
import { absolute } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import {
  type AnyModel,
  type HistoryFile,
  isAccepted,
  models,
  parseValue,
} from '../../harness/report/index.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { fileUrl } from '../output/file-url.ts'

const catalog = new Map<string, (initial?: never) => AnyModel>(
  Object.entries(models).map(([name, create]) => [name.replace(/[A-Z]/g, '-$&').toLowerCase(), create]),
)

export const modelNames = [...catalog.keys()].join(', ')

/**
 * A module exports its model as `default` or `model`, or as `init` and `step`, and may export `limits`.
 * @param initial in EDN or JSON
 * @throws RangeError
 */
export async function loadModel(
  shell: Shell,
  name: string,
  initial: string | undefined,
): Promise<{ readonly model: AnyModel }> {
  const create = catalog.get(name)
  if (!create && !/[./]/.test(name))
    throw new RangeError(`there is no model "${name}"; name a module, or one of ${modelNames}`)
  if (initial !== undefined && !(create && 'initial' in create()))
    throw new RangeError(
      `--initial applies only to the built-in registers and the counter, and not to ${name}`,
    )
  if (create) return { model: initial === undefined ? create() : create(trusted(parseValue(initial))) }
  try {
    const exported = await import(fileUrl(absolute(shell, name)))
    return { ...exported.limits, model: exported.model ?? exported.default ?? exported }
  } catch (cause) {
    throw new RangeError(`cannot load the model ${name}: ${messageOf(cause)}`, { cause })
  }
}

/** The built-in models that understand every operation of the file. */
export function modelsFor({ operations }: HistoryFile): string[] {
  return [...catalog]
    .map(([name, create]) => {
      const model = create()
      return operations.length > 0 && operations.every((each) => isAccepted(each, model)) ? name : undefined
    })
    .filter(isDefined)
}
