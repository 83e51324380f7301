/**
 * Renders the default flow control objects. Kubernetes publishes them only as Go values, so this needs Go.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'

const program = `package main

import (
	"encoding/json"
	"os"

	b "k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap"
)

func main() {
	json.NewEncoder(os.Stdout).Encode([]any{
		append(b.MandatoryPriorityLevelConfigurations, b.SuggestedPriorityLevelConfigurations...),
		append(b.MandatoryFlowSchemas, b.SuggestedFlowSchemas...),
	})
}
`

interface Default {
  readonly metadata: { readonly name: string }
  readonly spec: unknown
}

export function renderFlowControl(root: string): string {
  const directory = mkdtempSync(`${tmpdir()}/skedia-flow-control-`)
  try {
    writeFileSync(`${directory}/main.go`, program)
    const output = execFileSync('go', ['run', `${directory}/main.go`], { cwd: root, encoding: 'utf8' })
    const [levels, schemas]: readonly (readonly Default[])[] = JSON.parse(output)
    return [
      "import type { FlowSchemaSpec, PriorityLevelConfigurationSpec } from '../types.ts'\n",
      tableOf('priorityLevelSpecs', 'PriorityLevelConfigurationSpec', levels),
      tableOf('flowSchemaSpecs', 'FlowSchemaSpec', schemas),
    ].join('\n')
  } finally {
    rmSync(directory, { recursive: true })
  }
}

function tableOf(name: string, type: string, objects: readonly Default[] = []): string {
  const rows = objects.map(
    ({ metadata, spec }) => `${JSON.stringify(metadata.name)}:${JSON.stringify(spec)},\n`,
  )
  return `export const ${name}: Readonly<Record<string, ${type}>> = {\n${rows.join('')}}\n`
}
