// skedia test-controller --manifests config --scenario steps -- node main.mjs [BUG]
import { connectController } from 'skedia'
import { operator } from './operator.mjs'

await operator(process.argv[2])(await connectController(process.env.KUBECONFIG))
