%% The worker of test_worker_lives.py. amqp_client has no recovery, so each connection gets a new process.
-mode(compile).
-include_lib("amqp_client/include/amqp_client.hrl").

main([Address | Queues] = Arguments) ->
    logger:set_primary_config(level, none),
    {ok, _} = application:ensure_all_started(amqp_client),
    {_, Monitor} = spawn_monitor(fun() -> connect(Address, Queues) end),
    receive {'DOWN', Monitor, _, _, _} -> timer:sleep(100) end,
    main(Arguments).

connect(Address, Queues) ->
    [Host, Port] = string:split(Address, ":"),
    {ok, Connection} = amqp_connection:start(#amqp_params_network{host = Host, port = list_to_integer(Port)}),
    {ok, Ch} = amqp_connection:open_channel(Connection),
    monitor(process, Ch),
    amqp_channel:call(Ch, #'basic.qos'{prefetch_count = 10}),
    [amqp_channel:subscribe(Ch, #'basic.consume'{queue = list_to_binary(Queue)}, self()) || Queue <- Queues],
    serve(Ch).

serve(Ch) ->
    receive
        {#'basic.deliver'{delivery_tag = Tag}, #amqp_msg{props = Properties, payload = Body}} ->
            io:format("~s~n", [Body]),
            act(string:trim(io:get_line("")), Ch, Tag, Properties, <<Body/binary, "+">>),
            serve(Ch);
        {'DOWN', _, _, _, _} -> lost
    end.

act("ack", Ch, Tag, _, _) -> amqp_channel:call(Ch, #'basic.ack'{delivery_tag = Tag});
act("nack", Ch, Tag, _, _) -> amqp_channel:call(Ch, #'basic.nack'{delivery_tag = Tag, requeue = true});
act("reject", Ch, Tag, _, _) -> amqp_channel:call(Ch, #'basic.reject'{delivery_tag = Tag, requeue = false});
act("reply", Ch, Tag, #'P_basic'{reply_to = ReplyTo}, Result) ->
    amqp_channel:call(Ch, #'basic.publish'{routing_key = ReplyTo}, #amqp_msg{payload = Result}),
    amqp_channel:call(Ch, #'basic.ack'{delivery_tag = Tag});
act(Exchange, Ch, Tag, #'P_basic'{headers = Headers} = Properties, Result) ->
    amqp_channel:call(Ch, #'basic.publish'{exchange = list_to_binary(Exchange)},
                      #amqp_msg{props = Properties#'P_basic'{headers = [{<<"bellhop-ack">>, long, Tag} | Headers]},
                                payload = Result}).
