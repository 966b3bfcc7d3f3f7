#!/usr/bin/env bash
micromamba create --yes --no-deps --prefix "$PWD/conda" --channel conda-forge "gitea==$1"
