//go:build !extra

package main

const edition = "plain"
