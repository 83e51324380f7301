import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { isOnByDefault, kubernetesVersions } from './features.ts'
import { ignoredGates, implementedGates, missingGates, switchableGates } from './gates.ts'
import { gateStates } from './generated/releases.ts'

t.test('the code reads every gate that can be switched', async (t) => {
  const sources = ['lib/api', 'apiserver', 'controllers', 'scheduler', 'kubelet', 'addons/proxy', 'cli']
    .flatMap((root) =>
      readdirSync(root, { recursive: true, encoding: 'utf8' }).map((path) => `${root}/${path}`),
    )
    .filter((path) => path.endsWith('.ts') && !/\.test\.ts$|^lib\/api\/(generated|gates)/.test(path))
  const words = new Set(sources.flatMap((path) => readFileSync(path, 'utf8').split(/\W+/)))
  t.same(
    switchableGates.filter((gate) => !words.has(gate)),
    [],
  )
})

t.test('every gate that is on in some release is in exactly one list', async (t) => {
  const listed = [...switchableGates, ...implementedGates, ...ignoredGates, ...missingGates]
  const isEverOn = (gate: string) => kubernetesVersions.some((version) => isOnByDefault(gate, version))
  t.same(listed.filter(isEverOn).sort(), Object.keys(gateStates).filter(isEverOn).sort())
})
