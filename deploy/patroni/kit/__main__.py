import member

member.main()
