module.exports = require('./require-natively.cjs')('index')
