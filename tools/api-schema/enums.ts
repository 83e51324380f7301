/** Reads the values of enumerated fields from Go code, because the published OpenAPI files omit them. */
import { readFileSync } from 'node:fs'
import { isDefined } from '../../lib/platform/narrowing.ts'

export function renderEnums(root: string, typeNames: readonly string[]): string {
  const source = readFileSync(`${root}/pkg/generated/openapi/zz_generated.openapi.go`, 'utf8')
  const bodies = new Map(
    source.split('\nfunc schema_k8sio_').map((body) => [body.slice(0, body.indexOf('(')), body]),
  )
  const lines = typeNames.toSorted().flatMap((type) => {
    const fields = bodies.get(type.replace('io.k8s.', '').replaceAll('.', '_'))?.split(/^\t{5}"/m) ?? []
    return fields
      .map((field) => {
        const values = /^\t+Enum: +\[\]interface\{\}\{(.*)\},$/m.exec(field)?.[1]
        return values ? `  "${type}.${field.slice(0, field.indexOf('"'))}": [${values}],\n` : undefined
      })
      .filter(isDefined)
  })
  return `export const enums: Readonly<Record<string, readonly string[]>> = {\n${lines.join('')}}\n`
}
