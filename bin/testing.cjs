module.exports = require('./require-natively.cjs')('testing')
