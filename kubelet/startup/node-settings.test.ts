import { Command } from 'commander'
import t from 'tap'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import {
  addNodeSettingsFlags,
  type NodeSettings,
  nodeSettingsFlags,
  resolveNodeSettings,
} from './node-settings.ts'

const cwd = t.testdir({ 'ca.pem': '-----BEGIN CERTIFICATE-----', 'key.pem': 'a key' })

function settle(args: readonly string[], before?: NodeSettings): NodeSettings {
  const command = addNodeSettingsFlags(new Command())
    .exitOverride()
    .configureOutput({ writeErr: () => {} })
  const requested = command.parse(args, { from: 'user' }).opts<NodeSettings>()
  return resolveNodeSettings(createNodeFiles(), { requested, before, cwd })
}

void t.test(
  'settings are passed to the kubelets at every start until an empty value clears them',
  async (t) => {
    const mirror = '--registry-mirror=docker.io=https://mirror.example'
    const first = settle([mirror, '--registry-ca-file=ca.pem'])
    t.same(nodeSettingsFlags(settle([], first)), [mirror, `--registry-ca-file=${cwd}/ca.pem`])
    t.same(nodeSettingsFlags(settle(['--registry-mirror', '', '--registry-ca-file', ''], first)), [])
  },
)

void t.test('a mirror without a URL and a file without a certificate are refused', async (t) => {
  t.throws(() => settle(['--registry-mirror=docker.io=mirror']), /expected something like/)
  t.throws(() => settle(['--registry-ca-file=key.pem']), /registry CA file .*key.pem/)
})

void t.test('only namespaced sysctls can be allowed', async (t) => {
  const flag = '--allowed-unsafe-sysctls=net.core.*,kernel.sem'
  t.same(nodeSettingsFlags(settle([], settle([flag]))), [flag])
  t.throws(() => settle(['--allowed-unsafe-sysctls=vm.swappiness']), /not namespaced/)
})
